// Command gorm uses the database in DATABASE_URL through GORM, and reports its steps.
package main

import (
	"errors"
	"fmt"
	"log"
	"os"

	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
	"gorm.io/gorm/logger"
)

type sensor struct {
	gorm.Model
	Name     string `gorm:"size:40;uniqueIndex"`
	Readings []reading
}

type reading struct {
	ID       uint
	SensorID uint
	Celsius  float64
}

func step(name string, errs ...error) {
	if err := errors.Join(errs...); err != nil {
		fmt.Printf("%v\nfailed: %s\n", err, name)
	} else {
		fmt.Println("ok:", name)
	}
}

func equal(got, want any) error {
	if fmt.Sprint(got) != fmt.Sprint(want) {
		return fmt.Errorf("got %v, want %v", got, want)
	}
	return nil
}

func main() {
	db, err := gorm.Open(postgres.Open(os.Getenv("DATABASE_URL")), &gorm.Config{TranslateError: true, Logger: logger.Discard})
	if err != nil {
		log.Fatal(err)
	}
	step("`AutoMigrate` twice", db.AutoMigrate(&sensor{}, &reading{}), db.AutoMigrate(&sensor{}, &reading{}))

	var found sensor
	roof := sensor{Name: "roof", Readings: []reading{{Celsius: 190.0 / 9}, {Celsius: 1.0 / 81000}, {Celsius: 1e15}}}
	err = errors.Join(db.Create(&roof).Error, db.Preload("Readings", func(q *gorm.DB) *gorm.DB { return q.Order("id") }).First(&found).Error)
	step("associations with `float64` fields", err, equal(found.Readings, roof.Readings))

	step("conflicts", equal(errors.Is(db.Create(&sensor{Name: "roof"}).Error, gorm.ErrDuplicatedKey), true),
		db.Clauses(clause.OnConflict{Columns: []clause.Column{{Name: "name"}}, UpdateAll: true}).Create(&sensor{Name: "roof"}).Error)

	err = db.Transaction(func(tx *gorm.DB) error {
		return errors.Join(tx.Clauses(clause.Locking{Strength: "UPDATE"}).First(&found).Error, tx.Delete(&found).Error)
	})
	step("locks and soft deletion", err, equal(db.First(&sensor{}).Error, gorm.ErrRecordNotFound), db.Unscoped().First(&sensor{}).Error)
}
