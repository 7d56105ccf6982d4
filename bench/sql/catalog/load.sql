INSERT INTO model_1 (name) VALUES ('row :from');
